log-outputs: stderr
# error: :1: log-outputs: "stderr" where a list is wanted
