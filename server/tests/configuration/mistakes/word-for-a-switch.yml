pre-vote: maybe
# error: :1: pre-vote: expected true or false, found "maybe"
