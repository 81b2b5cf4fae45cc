// Package rootfs builds the Debian root file system that test hosts and test VMs run on, once, and says where it is.
//
// It owns the recipe: Debian trixie with criu 4.2.1 from forky and the programs that the tests move, such as redis,
// nginx and PostgreSQL. It never starts anything in the root file system and never changes it after the build: hosts
// write to a layer of their own. Start with Build and Dir.
//
// # Extras
//
// An extra is a layer of Debian packages over the root file system, built on first use ([Layers]). testbed's
// `--with rsync,beta:tools` gives rsync to every host and tools to beta alone. Tests use With and WithOn of
// cluster.Options.
//
//   - dbus, python: nothing; the root file system has both.
//   - podman: podman, crun, runc, netavark.
//   - docker: docker, compose, containerd, runc; needs --systemd.
//   - newer-docker: the same from Debian's next release, in place of docker.
//   - kube: containerd, runc and the CNI plugins, for nodes of Kubernetes.
//   - apparmor: AppArmor's parser, for the tests in virtual machines.
//   - php, java: PHP, a JDK.
//   - mariadb, rsync, jq: that program.
//   - cronie: that daemon in place of Debian's cron.
//   - zoo: Apache, FFmpeg, memcached, Prometheus, RabbitMQ.
//   - watching: Chromium, Prometheus.
//   - tools: tmux, aardvark-dns, SSSD with its proxy provider and NSS module.
//   - projects: busybox, git, Prometheus and its node exporter, for testenv/e2e/compose.
//   - site: the modules of Python and nginx for testenv/e2e/site.
//   - bare: takes away redis, nginx, PostgreSQL, Python and cron, with their users; apt finds them and site in a local
//     folder.
//   - lamp: Apache, php-fpm and MariaDB.
//   - web-server: Apache with PHP, WordPress, MariaDB, postfix, dovecot and bind9. file-server: Samba and its client.
//   - web-server-offered, file-server-offered: the same packages, not installed; apt finds them in a local folder.
//   - bird: BIRD 2.
//   - ifupdown, network-manager: that manager of the network; the root file system has systemd-networkd.
//   - ufw, firewalld: that firewall with Debian's defaults, in place of nftables.service; starts only under --systemd,
//     and you have to open it (docs/network.md).
//   - stress-ng, python-tests, postgresql-tests: the programs of `make soak JOB=suites` ([drover/testenv/e2e/suites]).
//   - systemd-252: Debian 12's systemd in place of the root file system's.
//   - patches: forky's packages of libc and three other libraries, and updates of nginx, redis and PostgreSQL with
//     Debian's scripts, not installed; OfferPatches gives them to a host's apt.
//   - criu-4.3: CRIU 4.3 in place of the root file system's.
//
// # CRIU 4.3
//
// The root file system has the CRIU of Debian forky, 4.2.1. A host can have 4.3 from the start, or get it while it
// runs:
//
//	bin/testbed cluster try --with beta:criu-4.3
//	bin/testbed upgrade-criu try alpha
//
// upgrade-criu installs the packages with dpkg and restarts nothing. Tests call UpgradeCRIU of a host. Any test
// has 4.3 on all hosts with DROVER_WITH=criu-4.3.
//
// The extra takes 4.3 from experimental or forky, whichever has it, on the mirror in the machine's apt sources. Its
// build fails if it gets another version. Once forky has 4.3, a newly built root file system has it too, and the extra
// changes nothing.
package rootfs
