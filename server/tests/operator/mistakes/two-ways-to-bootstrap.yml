initial-cluster: default=http://localhost:2380
discovery-srv: example.org
# error: multiple discovery or bootstrap flags are set.
