log-outputs: stderr
# error: :1: log-outputs: expected a list, found "stderr"
