// Package firewalls tests workers whose hosts run ufw or firewalld with Debian's defaults. It opens them as
// docs/firewalls.md and the doctor say.
package firewalls
