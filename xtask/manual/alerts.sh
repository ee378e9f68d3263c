# The alert rules are valid, and fire as their tests say.
needs promtool
promtool check rules "$CHECKOUT/packaging/prometheus/oxetcd.rules.yml"
promtool test rules "$CHECKOUT/packaging/prometheus/oxetcd.rules.test.yml"
