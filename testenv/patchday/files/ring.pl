# A server that has an io_uring that is tied to a thread, and so cannot be dumped. Each connection gets the next number, which it keeps in a file.
use IO::Socket;
my $params = "\0" x 9 . "\x10" . "\0" x 110; # IORING_SETUP_SINGLE_ISSUER
syscall(425, 4, $params) >= 0 or die "io_uring_setup: $!";
my $listener = IO::Socket::INET->new(LocalPort => 7000, Listen => 16, ReuseAddr => 1) or die "listen: $!";
open my $tickets, ">>", "/var/lib/ring/tickets" or die "open: $!";
while (my $client = $listener->accept) {
    syswrite $tickets, "." or die "write: $!";
    print $client -s $tickets;
    close $client;
}
