// Package patchday puts ordinary services on test hosts with systemd, and checks their answers while the hosts are
// patched. The test of docs/patch-hosts.md, the lab and the demo use it.
//
// Install knows nothing of drover. Visit starts the clients once the services have their addresses.
package patchday

import (
	"context"
	_ "embed"
	"fmt"
	"os"

	"golang.org/x/sync/errgroup"

	"drover/testenv/host"
)

var (
	//go:embed files/shop.py
	shop []byte
	//go:embed files/ring.pl
	ring []byte
)

// StartedFile lists the site's units that were active or had failed on a host just after an upgrade of its packages.
const StartedFile = "/var/log/started-by-packages"

// Fleet says where the services run at first. A host may have several roles.
type Fleet struct {
	Hosts []*host.Host // all get the units
	Site  *host.Host   // nginx, the application shop, redis and PostgreSQL
	Ring  *host.Host   // ring, whose io_uring cannot move
	Box   *host.Host   // tally, a redis in a container of podman; may be nil
}

const (
	units = `cd /etc/systemd/system
printf '[Unit]\nAfter=redis-server.service postgresql@%s-main.service\n[Service]\nExecStart=/usr/bin/python3 /srv/shop.py\n' \
	$(ls /usr/lib/postgresql) >shop.service
printf '[Service]\nExecStart=/usr/bin/perl /srv/ring.pl\nStateDirectory=ring\n' >ring.service
printf '[Install]\nWantedBy=multi-user.target\n' | tee -a shop.service >>ring.service
echo 'server { listen 80; keepalive_requests 1000000; location / { proxy_pass http://127.0.0.1:8000; } }' >/etc/nginx/sites-available/default
systemctl daemon-reload`

	// spare is what the manual asks of a host that does not run the site: else an upgrade would start its own copies.
	spare = `systemctl -q disable --now nginx redis-server postgresql`

	// watchUpgrades notes in StartedFile what is active or has failed whenever dpkg has run.
	watchUpgrades = `cat >/etc/apt/apt.conf.d/patchday <<'END'
DPkg::Post-Invoke {"systemctl list-units --plain --no-legend --state=active,activating,failed nginx.service redis-server.service postgresql@*.service >>` + StartedFile + `";};
END`

	startSite = `systemctl -q enable --now nginx redis-server postgresql postgresql@$(ls /usr/lib/postgresql)-main
runuser -u postgres -- psql -q -c "create user shop password 'shop'" -c 'create database shop owner shop' \
	-c '\c shop' -c 'set role shop' -c 'create table visits (key text primary key, n int)'
systemctl -q enable --now shop
until bash -c 'exec 3<>/dev/tcp/127.0.0.1/80; echo GET /first >&3; grep -q "1 1" <&3'; do sleep .1; done`

	startBox = `set /usr/bin/redis-server
tar -ch "$@" $(ldd "$@" | grep -o '/[^ :]* ') 2>/dev/null | podman import --quiet - redis
podman run -d --name tally --restart always --ip 10.88.5.1 -p 6380:6379 -v tally:/data redis redis-server --protected-mode no --dir /data`
)

// Install gives all hosts the units, and starts each service on its host.
func (f Fleet) Install(ctx context.Context) error {
	for _, h := range f.Hosts {
		for path, text := range map[string][]byte{"/srv/shop.py": shop, "/srv/ring.pl": ring} {
			if err := os.WriteFile(h.Path(path), text, 0o644); err != nil {
				return err
			}
		}
		script := units + "\n" + watchUpgrades
		if h != f.Site {
			script += "\n" + spare
		}
		if err := run(ctx, h, script); err != nil {
			return err
		}
	}
	if err := run(ctx, f.Site, startSite); err != nil {
		return err
	}
	if f.Box != nil {
		if err := run(ctx, f.Box, startBox); err != nil {
			return err
		}
	}
	return run(ctx, f.Ring, "systemctl -q enable --now ring")
}

// InstallSite starts only the site, at a second address of its host. The other hosts get nothing of it.
func (f Fleet) InstallSite(ctx context.Context, address string) error {
	if err := os.WriteFile(f.Site.Path("/srv/shop.py"), shop, 0o644); err != nil {
		return err
	}
	const restarts = `
rm ring.service
printf '[Service]\nRestart=on-failure\n' >>shop.service # it ends when a recovery has closed its connections
systemctl daemon-reload
systemctl try-restart nginx # it runs if apt has just installed it
`
	return run(ctx, f.Site, units+restarts+startSite+"\nip address add "+address+" dev eth0")
}

// Offer lets every host's apt find the packages of a patch day, an index of rootfs.Patched.
func (f Fleet) Offer(ctx context.Context, day int) error {
	for _, h := range f.Hosts {
		if err := h.OfferPatches(ctx, day); err != nil {
			return fmt.Errorf("offer patches to %s: %w", h.Name, err)
		}
	}
	return nil
}

// AllowReboots boots the hosts whenever they have shut down, until stop is called.
func (f Fleet) AllowReboots(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var firmware errgroup.Group
	for _, h := range f.Hosts {
		firmware.Go(func() error { return h.BootWhenDown(ctx) })
	}
	return func() error {
		cancel()
		return firmware.Wait()
	}
}

func run(ctx context.Context, h *host.Host, script string) error {
	_, err := h.Run(ctx, "sh", "-ec", script)
	return err
}
