package hosttest

// Upgrade returns a script that replaces files by longer ones, and records their sums, as dpkg does. The files are words
// for the shell, and end in version afterwards.
func Upgrade(version, files string) string {
	return `for f in ` + files + `; do
	cp -a $f $f.new; printf %s ` + version + ` >>$f.new
	old=$(md5sum <$f | cut -c 1-32) new=$(md5sum <$f.new | cut -c 1-32)
	grep -l "^$old " /var/lib/dpkg/info/*.md5sums | xargs -r sed -i "s,^$old\(  .*/${f##*/}\)\$,$new\1,"
	mv $f.new $f
done`
}
