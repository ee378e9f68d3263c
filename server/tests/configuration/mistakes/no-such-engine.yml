backend: paper
# error: unknown storage backend "paper": there are 
