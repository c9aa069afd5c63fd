# SPDX-License-Identifier: Apache-2.0
# Prints as JSON what cloud-init makes of a seed: read-seed.py CLOUD_INIT_ROOT FOLDER
# FOLDER/seed/nocloud has the seed's files. Only the NoCloud source runs, and it opens no device.
import json
import os
import sys

from cloudinit import distros, helpers, safeyaml, ssh_util, util
from cloudinit.config import schema
from cloudinit.distros import ug_util
from cloudinit.net import netplan, network_state
from cloudinit.sources import DataSourceNoCloud

root, folder = sys.argv[1:]
os.environ["DEBUG_PROC_CMDLINE"] = "console=ttyS0"
base = util.read_conf(root + "/etc/cloud/cloud.cfg")
base.update(datasource_list=["NoCloud"], datasource={"NoCloud": {"fs_label": None}})
paths = helpers.Paths({"cloud_dir": folder, "run_dir": folder})
distro = distros.fetch("debian")("debian", base["system_info"], paths)
source = DataSourceNoCloud.DataSourceNoCloud(base, distro, paths)
assert source._get_data()

configs = []
for data in (source.userdata_raw, source.vendordata_raw):
    if util.decode_binary(data).startswith("#cloud-config\n"):
        configs.append(safeyaml.load(data))
        schema.validate_cloudconfig_schema(configs[-1], schema.get_schema(), strict=True)
config = util.mergemanydict(configs + [base])
user, rights = ug_util.extract_default(ug_util.normalize_users_groups(config, distro)[0])
keys = [ssh_util.AuthKeyLineParser().parse(key) for key in source.get_public_ssh_keys()]
assert all(key.valid() for key in keys)

network = None
if source.network_config:
    state = network_state.parse_net_config_data(source.network_config, skip_broken=False)
    network = safeyaml.load(netplan.Renderer({"features": []})._render_content(state))["network"]
json.dump(
    {
        "id": source.get_instance_id(),
        "host": source.get_hostname(fqdn=True, metadata_only=True).hostname,
        "user": user,
        "sudo": rights["sudo"],
        "packages": config.get("packages"),
        "keys": [str(key) for key in keys],
        "network": network and network["ethernets"]["eth0"],
    },
    sys.stdout,
)
