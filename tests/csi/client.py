# SPDX-License-Identifier: Apache-2.0
"""A client of lunfs-csi, on Python's gRPC. Requests and replies are dictionaries with the specification's names."""
import os
import pathlib

import grpc
from google.protobuf import descriptor_pb2, message_factory

_DESCRIPTORS = pathlib.Path(os.environ.get("BUILD", "build"), "generated/fs/csi/rpc/messages.descriptors")
_MESSAGES = message_factory.GetMessages(descriptor_pb2.FileDescriptorSet.FromString(_DESCRIPTORS.read_bytes()).file)
_METHODS = {
    "NotifyRegistrationStatus": ("Registration", "Verdict", "Nothing"),
    "GetPluginInfo": ("Identity", "Nothing", "Identity"),
    "Probe": ("Identity", "Nothing", "Readiness"),
    "CreateVolume": ("Controller", "CreateRequest", "VolumeEntry"),
    "DeleteVolume": ("Controller", "VolumeId", "Nothing"),
    "ControllerExpandVolume": ("Controller", "GrowRequest", "Growth"),
    "ControllerPublishVolume": ("Controller", "VolumeId", "Nothing"),
    "ValidateVolumeCapabilities": ("Controller", "ValidateRequest", "Validation"),
    "GetCapacity": ("Controller", "CapacityRequest", "Capacity"),
    "ListVolumes": ("Controller", "ListRequest", "VolumeList"),
    "CreateSnapshot": ("Controller", "SnapshotRequest", "SnapshotEntry"),
    "DeleteSnapshot": ("Controller", "SnapshotId", "Nothing"),
    "ListSnapshots": ("Controller", "ListRequest", "SnapshotList"),
    "NodeGetInfo": ("Node", "Nothing", "NodeInfo"),
    "NodeStageVolume": ("Node", "StageRequest", "Nothing"),
    "NodeUnstageVolume": ("Node", "UnstageRequest", "Nothing"),
    "NodePublishVolume": ("Node", "PublishRequest", "Nothing"),
    "NodeUnpublishVolume": ("Node", "UnpublishRequest", "Nothing"),
    "NodeExpandVolume": ("Node", "NodeGrowRequest", "Growth"),
    "NodeGetVolumeStats": ("Node", "StatsRequest", "Stats"),
}
_MAPS = ("parameters", "mutable_parameters", "segments")


class Refusal(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code = code


def _encoded(value, name=""):
    if name in _MAPS:
        return [{"key": key, "value": text} for key, text in value.items()]
    if isinstance(value, dict):
        return {member: _encoded(content, member) for member, content in value.items()}
    if isinstance(value, list):
        return [_encoded(element) for element in value]
    return value.encode() if name == "name" else int(value) if name.endswith("_bytes") else value


def _decoded(message):
    result = {}
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if field.name in _MAPS:
            result[field.name] = {pair.key: pair.value for pair in value}
        elif field.label == field.LABEL_REPEATED:
            result[field.name] = [_decoded(element) if field.message_type else element for element in value]
        elif not field.message_type or message.HasField(field.name):
            result[field.name] = _decoded(value) if field.message_type else value
    return result


class Client:
    def __init__(self, socket):
        self._channel = grpc.insecure_channel(f"unix:{socket}", [("grpc.initial_reconnect_backoff_ms", 100),
                                                                 ("grpc.max_reconnect_backoff_ms", 100)])

    def call(self, method, **members):
        service, request, reply = _METHODS[method]
        package = "pluginregistration" if service == "Registration" else "csi.v1"
        send = self._channel.unary_unary(f"/{package}.{service}/{method}")
        try:
            answer = send(_MESSAGES[request](**_encoded(members)).SerializeToString(), timeout=300, wait_for_ready=True)
        except grpc.RpcError as error:
            raise Refusal(error.code().name, error.details()) from None
        return _decoded(_MESSAGES[reply].FromString(answer))
