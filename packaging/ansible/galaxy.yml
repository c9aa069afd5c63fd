# SPDX-License-Identifier: Apache-2.0
namespace: lunfs
name: lunvm
version: 0.0.0  # `make ansible` puts in the version of lunfs
readme: README.md
authors: [The lunfs authors]
description: Set up a lunfs cluster, and declare and list its VMs
license: [Apache-2.0]
tags: [infrastructure, linux, storage]
