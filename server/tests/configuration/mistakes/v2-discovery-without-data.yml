discovery: http://127.0.0.1:1/token
# error: a new one needs --discovery-token and --discovery-endpoints
