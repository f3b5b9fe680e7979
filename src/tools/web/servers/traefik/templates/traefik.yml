# picored writes it again whenever a server's state changes. Traefik cannot send a text, so a test is answered with a
# header. `ipAllowList` admits nobody here: it is the only way to answer with a given status.

http:
  routers:
    picored-revision:
      rule: '<<hosts>> && Path(`/.picored-web/revision`)'
      priority: 2000000010
      entryPoints: <<entry_points>>
      tls: {}
      middlewares: [picored-revision, picored-200]
      service: noop@internal
    picored-revision-plain:
      rule: '<<hosts>> && Path(`/.picored-web/revision`)'
      priority: 2000000010
      entryPoints: <<entry_points>>
      middlewares: [picored-revision, picored-200]
      service: noop@internal

    # The relay for ACME challenges. Picored-Relay counts the servers that have lacked the token.
    # A server without a lease is asked by HTTPS, so each router has a twin for that.
    # for relay_doors
    picored-own-token<<door>>:
      rule: 'PathRegexp(`^/[.]well-known/acme-challenge/.*<<answer>>$`)<<only_relayed>>'
      priority: 2000000013
      entryPoints: <<door_points>>
      <<tls>>
      middlewares: [picored-answer, picored-200]
      service: noop@internal
    # With allowACMEByPass, the other sites' routers would get their challenges.
    picored-tokens<<door>>:
      rule: 'PathPrefix(`/.well-known/acme-challenge/`)<<only_relayed>>'
      priority: 2000000011
      entryPoints: <<door_points>>
      <<tls>>
      middlewares: [picored-token]
      service: acme-http@internal
    # end
    # for hop_doors
    picored-relay-<<number>><<door>>:
      rule: '<<hosts>> && PathPrefix(`/.well-known/acme-challenge/`) && <<asked>><<only_relayed>>'
      priority: 2000000012
      entryPoints: <<door_points>>
      <<tls>>
      middlewares: [picored-token, picored-relay-<<number>>, picored-ask]
      service: acme-http@internal
    # end

    # Traefik believes the headers of the addresses in `trustedIPs`. Without a lease, one of ours must show the secret.
    # for forgeries
    picored-forgery:
      rule: '<<hosts>> && (<<names_visitor>>) && !HeaderRegexp(`Picored-Secret`, `^(<<secrets>>)$`)'
      priority: 2000000009
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-412]
      service: noop@internal
    # end

    # A write to a read-only server goes to the primary, or gets 503. A WebSocket counts as a write.
    # for passing_writes
    picored-pass-writes-<<label>>:
      rule: '<<host>> && <<write>> && <<visitor>>'
      priority: 2000000008
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-step]
      service: picored-<<label>>-<<number>>
    # end
    # insert traefik-read-only.yml

    # Test N is answered by peer N. A server may also have the home page passed to it, to compare it.
    # for ways
    picored-test-<<label>>-<<number>>:
      rule: '<<host>> && Method(`GET`) && <<from_server>> && (Path(`/.picored-web/test/<<number>>`) && !HeaderRegexp(`Picored-Step`, `.`) || Path(`/`) && Header(`Picored-Step`, `test<<number>>`))'
      priority: 2000000006
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-step]
      service: picored-<<label>>-<<number>>
    # end
    # for hands_over
    # Traefik has dropped X-Forwarded-For if it does not trust the sender.
    picored-stranger:
      rule: '<<hosts>> && HeaderRegexp(`Picored-Step`, `.`) && !HeaderRegexp(`X-Forwarded-For`, `.`)'
      priority: 2000000005
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-412]
      service: noop@internal
    picored-tested:
      rule: '<<hosts>> && PathRegexp(`^/[.]picored-web/test/[1-9]`) && HeaderRegexp(`Picored-Step`, `.`)'
      priority: 2000000004
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-answer, picored-200]
      service: noop@internal
    # Test 0 is answered like a page of the site.
    picored-test:
      rule: '<<hosts>> && Path(`/.picored-web/test/0`)'
      priority: 2000000001
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-answer, picored-200]
      service: noop@internal
    # end

    # A marked server refuses the visitors of others, and passes its own on.
    # for out
    picored-out-<<label>>:
      rule: '<<host>> && HeaderRegexp(`Picored-Step`, `.`)'
      priority: 2000000003
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-503]
      service: noop@internal
    # end
    # for passing_all
    picored-pass-<<label>>:
      rule: '<<host>> && <<visitor>>'
      priority: 2000000002
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-step]
      service: picored-<<label>>-<<number>>
    # end

    # A stopped container loses its router, and then this one gets its visitors.
    # for passing
    picored-spare-<<label>>:
      rule: '<<host>> && <<visitor>>'
      priority: 1
      entryPoints: <<secure>>
      tls: {}
      middlewares: [picored-step]
      service: picored-<<label>>-<<number>>
    # end

  middlewares:
    picored-200: {ipAllowList: {sourceRange: [0.0.0.0/32], rejectStatusCode: 200}}
    picored-412: {ipAllowList: {sourceRange: [0.0.0.0/32], rejectStatusCode: 412}}
    picored-503: {ipAllowList: {sourceRange: [0.0.0.0/32], rejectStatusCode: 503}}
    picored-revision: {headers: {customResponseHeaders: {Picored-Revision: "<<revision>>"}}}
    picored-answer: {headers: {customResponseHeaders: {Picored-Answer: "<<answer>>", Picored-Files: "<<files_id>>"}}}
    picored-read-only: {headers: {customResponseHeaders: {Picored-Read-Only: "1", Retry-After: "<<retry_after>>"}}}
    # A router that names this one does not work without this file. So a standby that lacks the file takes no write.
    picored-guard: {headers: {customResponseHeaders: {Picored-Guard: "1"}}}
    picored-step: {headers: {customRequestHeaders: {Picored-Step: traefik, Picored-Secret: "<<secret>>"}}}
    # `{url}` is the whole path, with %2F for each slash.
    picored-token: {replacePathRegex: {regex: "^.*(?:/|%2F)", replacement: /.well-known/acme-challenge/}}
    # for asks
    picored-ask:
      errors: {status: ["404"], statusRewrites: {"404": 200}, service: <<relay_service>>, query: "/.well-known/acme-challenge/{url}"}
    # end
    # for hops
    picored-relay-<<number>>: {headers: {customRequestHeaders: {Picored-Relay: "<<number>>", Cookie: "", Authorization: ""}}}
    # end

  services:
    # Traefik refuses an empty section.
    picored-none: {loadBalancer: {servers: [{url: "http://192.0.2.255"}]}}
    # for only_hop
    picored-relay-<<number>>: {loadBalancer: {serversTransport: picored-relay, servers: [{url: "<<url>>"}]}}
    # end
    # for watched_hops
    picored-relay-<<number>>:
      loadBalancer:
        serversTransport: picored-relay
        servers: [{url: "<<url>>"}]
        healthCheck: {path: /.picored-web/revision, hostname: "<<first_name>>", followRedirects: false, interval: 10s, timeout: 5s}
    # end
    # for hops_with_fallback
    picored-relay-from-<<number>>: {failover: {service: picored-relay-<<number>>, fallback: <<fallback>>, healthCheck: {}}}
    # end
    # for ways
    picored-<<label>>-<<number>>: {loadBalancer: {serversTransport: picored-<<label>>-<<number>>, servers: [{url: "https://<<peer>>"}]}}
    # end

  serversTransports:
    picored-relay:
      serverName: "<<first_name>>"
      rootCAs: <<authorities>>
      forwardingTimeouts: {dialTimeout: <<timeout>>s, responseHeaderTimeout: 10s}
    # HTTP/2's pings find a dead peer on a kept connection.
    # for ways
    picored-<<label>>-<<number>>:
      serverName: <<name>>
      rootCAs: <<authorities>>
      forwardingTimeouts: {dialTimeout: <<timeout>>s, idleConnTimeout: <<idle>>s, readIdleTimeout: 2s, pingTimeout: 3s}
    # end
