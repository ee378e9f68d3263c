raft-read-timeout: 1
# error: :1: unknown key "raft-read-timeout": it is available only as a command-line flag
