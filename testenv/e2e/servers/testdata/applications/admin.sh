case $1 in
change)
	echo "NAME = 'plugin $2'" >"/opt/ledger/plugins/p$2.py"
	runuser -u ann -- sh -ec "echo 'photo $2' >/home/ann/public_html/photo$2; rm -f /home/ann/draft*; echo draft >/home/ann/draft$2"
	useradd --create-home "person$2"
	printf 'person%s:secret\nann:secret%s\n' "$2" "$2" | chpasswd
	runuser -u "person$2" -- python3 -c "import os; os.chdir('/home/person$2'); open('notes', 'w').write('mine'); os.setxattr('notes', 'user.tag', b'red')"
	;;
check)
	printf 'secret%s\0' "$2" | unix_chkpwd ann nonull
	for round in $(seq "$2"); do
		printf 'secret\0' | unix_chkpwd "person$round" nonull
		runuser -u "person$round" -- grep mine "/home/person$round/notes"
	done
	test "$(ls /home/ann/draft*)" = "/home/ann/draft$2"
	crontab -l -u ann | grep '^0 0 29 2 .*pages.tar'
	systemctl is-active ledger-export.timer cron
	systemctl start ledger-export.service
	grep "order1.*order$2\|^order$2" /var/backups/ledger/orders
	;;
esac
