services:
  nginx:
    image: nginx:stable
    restart: on-failure
    depends_on: [wordpress]
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - html:/var/www/html:ro
    labels:
      creel.http.hosts: ${HOST:-wordpress.internal}

  wordpress:
    image: wordpress:fpm
    restart: on-failure
    depends_on:
      db:
        condition: service_healthy
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:?}
      WORDPRESS_LOGGED_IN_KEY_FILE: /run/secrets/login_key
      WORDPRESS_CONFIG_EXTRA: |
        define('WP_HOME', 'https://${HOST:-wordpress.internal}');
        define('WP_SITEURL', WP_HOME);
    secrets: [login_key]
    volumes:
      - html:/var/www/html
      - ./mu-plugins:/var/www/html/wp-content/mu-plugins:ro

  db:
    image: mariadb:10.11
    restart: on-failure
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: ${DB_PASSWORD:?}
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
    healthcheck:
      test: [CMD, healthcheck.sh, --connect, --innodb_initialized]
      start_period: 1m
      interval: 10s
    volumes:
      - db:/var/lib/mysql

volumes:
  html:
  db:

secrets:
  login_key:
    environment: LOGIN_KEY
