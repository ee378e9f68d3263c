feature-gates: Nope=true
# error: :1: feature-gates: invalid value "Nope=true": unrecognized feature gate: Nope
