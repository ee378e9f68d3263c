listen-client-urls: http://example.org:2379
# error: expected IP in URL for binding (http://example.org:2379)
