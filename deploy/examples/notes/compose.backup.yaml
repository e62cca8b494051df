# for a cluster with a backup repository (creel backup init)
services:
  db:
    labels:
      creel.backup.continuous: postgres
    # for dumps that you make by hand
    volumes: ["backups:/backups"]

volumes:
  backups:
