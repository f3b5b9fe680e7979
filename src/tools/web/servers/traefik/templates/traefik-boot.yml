# At a boot, this file is copied into Traefik's folder. It refuses writes until picored has started, and deleted the copy.

http:
  routers:
    # insert traefik-read-only.yml
