client-transport-security:
  <<: tls
# error: :2: the merge key << takes a mapping or a list of mappings
