// Package servers tests that nothing stays behind when a whole server is replaced or recovered.
//
// # Three servers
//
// Each is installed from Debian's packages with their default settings, and is given no volume:
//
//   - web: WordPress with MariaDB, mail and a name server.
//   - files: Samba and a compose project.
//   - applications: programs in /opt and in a home, with jobs, and people's files.
//
// Only Samba has a setting for drover's sake, which its install.sh names.
//
// The hosts have aged differently (testdata/age.sh). A server's folder in testdata has three scripts. install.sh sets it up.
// admin.sh runs on the host that has the services, and client.py on a client. Both take a verb and a round: "change" adds
// that round's data, and "check" uses every function and expects the data of all rounds so far. The client's "ready" succeeds
// once the services answer. Round 1 is before the
// adoption, round 2 after drover prepare, and round 3 after the first restore point.
//
// The oracle in oracle_test.go knows nothing of drover. It reads two hosts' whole file systems, and accepts a difference
// only if it is on its own list of a host's identity, or if drover list local has reported it as needing a decision. A
// file that was removed on the source, and that a package's script makes again, must be listed as only on the target.
//
// # Drawn data
//
// TestAProgramFindsDrawnData puts data of drawn shapes at drawn paths, and lets testdata/drawn.py reach it in drawn ways.
// The program's plan is encoded, so that no setting names a path. Its oracle is the same program on the source.
//
// Start with servers_test.go.
package servers
