FROM programs:1
COPY --chmod=755 ledger.sh /www/cgi-bin/ledger
COPY version /built
