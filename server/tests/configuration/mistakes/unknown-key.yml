nope: 1
# error: :1: unknown key "nope"
