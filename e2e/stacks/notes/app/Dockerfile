FROM programs:1
COPY --chmod=755 notes.sh /www/cgi-bin/notes
COPY migration.sql version /
CMD ["busybox", "httpd", "-f", "-p", "8000", "-h", "/www"]
