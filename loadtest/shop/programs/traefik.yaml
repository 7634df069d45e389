# Traefik's routes. live_shop.py has its static configuration.
http:
  routers:
    shop:
      rule: PathPrefix(`/`)
      service: frontend
  services:
    frontend:
      loadBalancer:
        servers:
          - url: 'http://{{ env "SHOP_FRONTEND" }}'
