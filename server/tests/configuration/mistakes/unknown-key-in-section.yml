name: a
client-transport-security:
  nope: 1
# error: :3: unknown key "client-transport-security.nope"
