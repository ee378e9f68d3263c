listen-client-urls: https://127.0.0.1:2379
advertise-client-urls: https://127.0.0.1:2379
client-transport-security:
  cert-file: /nowhere/a.pem
  key-file: /nowhere/a.key
# error: /nowhere/a.pem
