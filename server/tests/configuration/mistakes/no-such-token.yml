auth-token: paper
# error: --auth-token: 
