name: a
initial-cluster: b=http://localhost:2380
# error: couldn't find local name "a" in the initial cluster configuration
