# The application of all projects. /put/KEY stores a key, /list returns all, and /version names the image and GREETING.
# STORE selects where keys go: postgres, redis, git or a file in /data.
use IO::Socket::INET; use IPC::Open2; $| = 1;
$SIG{TERM} = sub { exit 0 }; $SIG{PIPE} = "IGNORE";
sub slurp { open my $f, "<", shift or return ""; join "", <$f> }
sub append { open my $f, ">>", "/data/keys" or die $!; print $f "$_[0]\n"; close $f or die $! }

# ask sends a line to the database's client, which keeps one connection, and returns the answer.
sub ask {
	my ($line, @client) = @_;
	for (1, 2) {
		$client ||= open2($from, $to, @client);
		print $to "$line\n";
		my $answer = <$from>;
		return $answer if defined $answer;
		waitpid $client, 0; $client = 0;
	}
	die "no database\n";
}
sub sql { ask($_[0], qw(psql -qAtX -v ON_ERROR_STOP=1 -U postgres -h), $ENV{DB_HOST}) }
sub redis { ask($_[0], qw(sh -c), "exec redis-cli -h $ENV{DB_HOST} 2>&1") }
sub git { system(qw(git -C /data -c user.name=forge -c user.email=forge@example.org -c gc.auto=0), @_) == 0 or die "git fails\n" }
%stores = (
	file     => [\&append, sub { slurp "/data/keys" }],
	postgres => [sub { sql "insert into keys values ('$_[0]') returning 1;"; append @_ }, sub { sql "select string_agg(key, ' ') from keys;" }],
	redis    => [sub { redis("append keys '$_[0] '") =~ /^\d/ or die "redis fails\n" }, sub { redis "get keys" }],
	git      => [sub { git qw(commit -q --allow-empty -m), $_[0] }, sub { scalar `git -C /data log --format=%s` }],
);
($put, $list) = @{$stores{$ENV{STORE} || "file"}};

$listener = IO::Socket::INET->new(LocalPort => 8000, Listen => 64, ReuseAddr => 1) or die $!;
while ($c = $listener->accept) {
	sysread($c, $request, 4096) or next;
	$_ = (split " ", $request)[1];
	$body = eval { m{^/put/(\w+)} ? do { $put->("$1"); "" } : m{^/list} ? $list->() : slurp("/VERSION") . " $ENV{GREETING}" };
	printf $c "HTTP/1.0 %s\r\n\r\n%s", $@ ? "500 Failed" : "200 OK", $@ || $body;
	close $c;
}
