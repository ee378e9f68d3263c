client-transport-security:
	auto-tls: true
# error: indent with spaces
