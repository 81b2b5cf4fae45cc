// Package firewalls tests workers whose hosts run ufw or firewalld with Debian's defaults. It opens them as
// docs/network.md and the doctor say.
package firewalls
