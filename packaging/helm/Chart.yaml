apiVersion: v2
name: oxetcd
description: An etcd cluster whose members join, replace and promote themselves
version: 0.1.4
# The first release in which a StatefulSet's retention policy for volumes is on by default.
kubeVersion: ">=1.27.0-0"
