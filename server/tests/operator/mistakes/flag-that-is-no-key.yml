raft-read-timeout: 1
# error: :1: unknown key "raft-read-timeout": it is a flag of the command line only
