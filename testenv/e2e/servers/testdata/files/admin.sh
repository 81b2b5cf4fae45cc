case $1 in
change)
	useradd --create-home --groups staff-share "person$2"
	printf 'secret\nsecret\n' | smbpasswd -s -a "person$2"
	printf 'secret%s\nsecret%s\n' "$2" "$2" | smbpasswd -s person1
	runuser -u "person$2" -- sh -ec "echo 'private $2' >/home/person$2/private"
	echo "# round $2" >>/opt/tickets/compose.yaml
	;;
check)
	cd /opt/tickets
	grep "round $2" compose.yaml
	test "$(docker compose ps --quiet | wc -l)" = 2
	;;
esac
