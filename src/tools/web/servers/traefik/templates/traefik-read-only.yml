# for read_only
picored-read-only-<<label>>:
  rule: '<<host>> && <<write>>'
  priority: 2000000007
  entryPoints: <<entry_points>>
  tls: {}
  middlewares: [picored-read-only, picored-503]
  service: noop@internal
picored-read-only-plain-<<label>>:
  rule: '<<host>> && <<write>>'
  priority: 2000000007
  entryPoints: <<entry_points>>
  middlewares: [picored-read-only, picored-503]
  service: noop@internal
# end
