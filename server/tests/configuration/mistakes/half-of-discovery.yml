discovery-config:
  token: t
# error: both --discovery-token and --discovery-endpoints must be set
