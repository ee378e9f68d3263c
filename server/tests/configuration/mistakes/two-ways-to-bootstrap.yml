initial-cluster: default=http://127.0.0.1:2380
discovery-srv: example.org
# error: multiple discovery or bootstrap flags are set.
