initial-cluster-state: old
# error: :1: initial-cluster-state: invalid value "old": invalid value
