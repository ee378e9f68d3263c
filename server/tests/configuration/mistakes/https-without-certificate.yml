listen-client-urls: https://127.0.0.1:2379
# error: TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:2379 with HTTPS scheme
