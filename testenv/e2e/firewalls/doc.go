// Package firewalls tests workers whose hosts run ufw or firewalld with Debian's defaults. It opens them as
// docs/network.md and the doctor say. Workloads with each kind of address then keep their connections through a
// rollback, moves and reloads.
package firewalls
