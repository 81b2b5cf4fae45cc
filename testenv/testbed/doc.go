// Command testbed builds the test bed and runs hosts on it by hand.
//
// docs/testing.md#the-lab introduces it, and `testbed --help` lists its verbs. Each builds the root file system and the
// extras ([drover/testenv/rootfs]) when it needs them. The verb up opens a bed of bare hosts at 10.77.0.1, 10.77.0.2
// and so on, and takes --systemd and --with as cluster does.
//
// # Power
//
// `testbed power` works on the beds of `testbed cluster` and `testbed up`, once they have said that they are up. It
// switches the named hosts at the same time and leaves alone those that are in that state already. If one name is
// unknown, it switches none.
//
//   - `power off` kills every process and empties /run and /tmp. All other files stay, also those that were not synced.
//   - `power on` returns when the hosts have booted. A cluster's host starts its daemon again, but the coordinators may
//     not have heard from it yet. Under --systemd the worker starts because its unit is enabled; no host has a
//     coordinator's unit.
//   - To restart a daemon after a change of its configuration, switch its host off and on.
//   - The sockets of a host's processes are closed, so their peers notice. Cut its link first to keep them in the dark.
//   - A host that runs `systemctl poweroff` or `systemctl reboot` stays off until `power on`, except under --site.
//   - `testbed list` shows such a host as alpha(off), and `testbed exec` refuses it.
package main
