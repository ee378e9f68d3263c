PeerTLSInfo:
  CipherSuites: [49199]
# error: :2: PeerTLSInfo.CipherSuites is not supported: use cipher-suites
