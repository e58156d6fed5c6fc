FROM node:24-slim
WORKDIR /app
# `npm run pack` in a clone of grp writes this folder. Copy it beside this file.
COPY tarballs/ tarballs/
COPY package.json ./
RUN npm install --omit=dev ./tarballs/*.tgz && install -d -o node -g node -m 0700 /var/lib/service
COPY server.js ./
USER 1000
ENV BIND=0.0.0.0:7946
ENV DATA_DIR=/var/lib/service/grp
EXPOSE 8080
HEALTHCHECK --interval=5s --start-period=60s \
  CMD ["node", "-e", "fetch('http://127.0.0.1:8080/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
# Without npm in between, so that the program gets SIGTERM.
CMD ["node", "server.js"]
