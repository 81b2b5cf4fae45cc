// Package accounts keeps the users and groups of hosts in step. Store.Export returns a host's Table, and Store.Merge adds
// another host's, entry by entry. Start with merge.go, which has the rules and touches no file.
//
// The files in /etc say neither when an entry was changed nor that one was deleted. So each host keeps a ledger, and
// compares it with the files every second:
//
//   - An account gets a random mark when it is first seen. Two hosts have the same account if they share a mark. A name
//     is not enough, because two hosts may each have their own ann.
//   - A password and a profile each have a version. That is the time of the change, but always later than the version that
//     it replaces, so a wrong clock cannot make a change lose against its predecessor.
//   - The marks of deleted accounts are kept for good, and travel with each Table.
//
// A guest is a person who has come to a host with services of its own. The files have a guest without a shell and without
// the groups of administrators. The ledger has the full entry, and passes that on.
//
// A Table has the hashes of passwords. Only its Outline may be shown or logged.
package accounts
