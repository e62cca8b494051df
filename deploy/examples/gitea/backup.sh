# Dumps Gitea a minute after the start and then daily, and keeps one dump for each day of the week.
trap 'exit 0' TERM
chown git /dumps
sleep 60 & wait
while true; do
  rm -f /dumps/new.zip
  su git -c 'gitea dump --quiet --file /dumps/new.zip' && mv /dumps/new.zip "/dumps/$(date +%a).zip"
  sleep 86400 & wait
done
