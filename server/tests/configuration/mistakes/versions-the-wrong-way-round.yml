tls-min-version: TLS1.3
tls-max-version: TLS1.2
# error: min version (TLS1.3) is greater than max version (TLS1.2)
