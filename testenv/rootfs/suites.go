package rootfs

// These extras have programs that check themselves, for testenv/e2e/suites.
const (
	StressNG      = "stress-ng"
	PythonTests   = "python-tests"
	PostgresTests = "postgresql-tests"
)

// PostgresTestsDir has PostgreSQL's src/test/regress and regress.so, on a host with the extra PostgresTests.
const PostgresTestsDir = "/" + toolDir + "/regress"

// postgresTestsArgs take the tests from Debian's source package, because no binary package has them. The headers for
// their library are only unpacked: installing them would bring a second compiler.
var postgresTestsArgs = []string{`--customize-hook=set -e; export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
mkdir "$1/tmp/source" "$1` + PostgresTestsDir + `"; cd "$1/tmp/source"
sed -n 's/^deb \(.* ` + suite + ` main\)$/deb-src \1/p' "$1/etc/apt/sources.list" | sort -u >"$1/etc/apt/sources.list.d/source.list"
apt-get -q update
apt-get -q source --download-only postgresql-17/` + suite + `
apt-get -q download postgresql-server-dev-17/` + suite + `
chroot "$1" sh -c 'tar -xjf /tmp/source/*.orig.tar.bz2 -C ` + PostgresTestsDir + ` --no-same-owner --strip-components 4 --wildcards "*/src/test/regress"'
dpkg-deb -x ./*.deb .
gcc -O2 -shared -fPIC -fwrapv -fno-strict-aliasing -D_GNU_SOURCE -I usr/include/postgresql/17/server -o "$1` + PostgresTestsDir + `/regress.so" "$1` + PostgresTestsDir + `/regress.c"
cd "$1` + PostgresTestsDir + `"; ln -s /usr/lib/postgresql/17/lib/autoinc.so /usr/lib/postgresql/17/lib/refint.so .
rm -r "$1/tmp/source" "$1/etc/apt/sources.list.d/source.list"`}
