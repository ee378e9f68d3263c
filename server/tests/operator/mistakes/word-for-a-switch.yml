pre-vote: maybe
# error: :1: pre-vote: "maybe" where true or false is wanted
