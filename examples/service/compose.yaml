# Three containers with a volume each. Run: CLUSTER_KEY=$(openssl rand -base64 32) docker compose up --build
x-service: &service
  build: .
  restart: unless-stopped
  stop_grace_period: 40s
  environment:
    PEERS: grp:7946
    # Without it, server.js does not start. `docker compose down` and `logs` do not need it.
    CLUSTER_KEY: ${CLUSTER_KEY:-}
  networks:
    default:
      aliases: [grp] # this name has the addresses of all three

services:
  one:
    <<: *service
    hostname: one
    ports: ['127.0.0.1:8081:8080']
    volumes: ['one:/var/lib/service']
  two:
    <<: *service
    hostname: two
    ports: ['127.0.0.1:8082:8080']
    volumes: ['two:/var/lib/service']
  three:
    <<: *service
    hostname: three
    ports: ['127.0.0.1:8083:8080']
    volumes: ['three:/var/lib/service']

volumes:
  one:
  two:
  three:
