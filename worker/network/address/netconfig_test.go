package address

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/errs"
)

var eth0 = configuredLink{"eth0", 2}

// managed says that ifupdown and networkd are in charge of eth0.
var managed = map[string]string{
	"/run/network/ifstate":       "lo=lo\neth0=eth0\n",
	"/run/systemd/netif/links/2": "ADMIN_STATE=configured\nNETWORK_FILE=/etc/systemd/network/lan.network\n",
}

// hostWith returns a host that has files, with an address in the place of each OWN.
func hostWith(t *testing.T, own string, files ...map[string]string) netConfig {
	t.Helper()
	h := netConfig{t.TempDir()}
	for _, some := range files {
		for file, text := range some {
			if err := os.MkdirAll(filepath.Dir(h.path(file)), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(h.path(file), []byte(strings.ReplaceAll(text, "OWN", own)), 0o640); err != nil {
				t.Fatal(err)
			}
		}
	}
	return h
}

func TestOnlyTheHostsAddressIsReplacedAndTheOppositeRestoresIt(t *testing.T) {
	const v4, v6 = "10.0.0.5 10.0.0.99", "fd00::5 fd00::99"
	for name, tc := range map[string]struct {
		addresses string
		files     map[string]string
	}{
		"a netmask, and like addresses": {v4, map[string]string{"/etc/network/interfaces": "# was 10.0.0.5\niface eth0 inet static\n" +
			"\taddress OWN\n\tnetmask 255.255.255.0\n\tgateway 10.0.0.51\n\tdns-nameservers 110.0.0.5 10.0.0.5\n\tup ip route add 10.9.0.0/16 dev eth0 src OWN"}},
		"sources that include each other": {v4, map[string]string{
			"/etc/network/interfaces":         "source interfaces.d/*.cfg\nsource-directory /etc/network/more\n",
			"/etc/network/interfaces.d/a.cfg": "source /etc/network/interfaces\niface eth0 inet static\n  address OWN/24\r\n",
			"/etc/network/interfaces.d/a.old": "iface eth0 inet static\n  address 10.0.0.5/24\n",
			"/etc/network/more/routes":        "  post-up ip route add default via 10.0.0.1 src OWN\n",
			"/etc/network/more/routes.bak":    "  address 10.0.0.5\n",
		}},
		"a drop-in": {v6, map[string]string{
			"/etc/systemd/network/lan.network":          "[Network]\nDNS=fd00::5\n;Address=fd00::5/64\nAddress=fd00::50/64\n",
			"/etc/systemd/network/lan.network.d/a.conf": "[Address]\nAddress = OWN/64\n[Route]\nPreferredSource=OWN\n",
		}},
		"an idle keyfile": {v4, map[string]string{
			"/etc/systemd/network/lan.network":                       "[Network]\nAddress=OWN/24\n",
			"/etc/NetworkManager/system-connections/a.nmconnection":  "[ipv4]\naddress1=OWN/24,10.0.0.1\ndns=10.0.0.5;\nroute1_options=mtu=1400,src=OWN\n",
			"/etc/NetworkManager/system-connections/a.nmconnection~": "[ipv4]\naddress1=10.0.0.5/24\n",
		}},
		"cloud-init that leaves the network alone": {v4, map[string]string{
			"/etc/cloud/cloud.cfg": "", "/etc/cloud/cloud.cfg.d/99.cfg": "network: {config: disabled}\n",
			"/etc/network/interfaces": "source interfaces.d/*\n", "/etc/network/interfaces.d/50-cloud-init": "  address OWN/24\n",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			words := strings.Fields(tc.addresses)
			own, spare := netip.MustParseAddr(words[0]), netip.MustParseAddr(words[1])
			h := hostWith(t, own.String(), managed, tc.files)
			for _, step := range [][2]netip.Addr{{own, spare}, {spare, own}} {
				if _, err := h.Check(t.Context(), eth0, step[0], step[1]); err != nil {
					t.Fatal(err)
				}
				if err := h.Replace(step[0], step[1]); err != nil {
					t.Fatal(err)
				}
				if h.Assigns(step[0]) || !h.Assigns(step[1]) {
					t.Errorf("%s has not taken the place of %s", step[1], step[0])
				}
				for file, text := range tc.files {
					info, _ := os.Stat(h.path(file))
					if want := strings.ReplaceAll(text, "OWN", step[1].String()); h.read(file) != want || info.Mode() != 0o640 {
						t.Errorf("%s has the mode %s and\n%s\nwant\n%s", file, info.Mode(), h.read(file), want)
					}
				}
			}
		})
	}
}

func TestAnAddressIsFoundHoweverItIsSpelled(t *testing.T) {
	h := hostWith(t, "FD00:0:0::0005", map[string]string{"/etc/network/interfaces": "  address OWN/64\n"})
	if !h.Assigns(netip.MustParseAddr("fd00::5")) {
		t.Error("it is not found")
	}
}

func TestWhatCouldBringTheAddressBackIsRefused(t *testing.T) {
	const interfaces, static = "/etc/network/interfaces", "iface eth0 inet static\n  address OWN/24\n"
	for want, files := range map[string]map[string]string{
		"has not got":                    {interfaces: "iface eth0 inet dhcp\n"},
		"from a file of":                 {"/etc/systemd/network/other.network": "Address=OWN/24\n"},
		"netplan sets":                   {interfaces: static, "/etc/netplan/a.yaml": "addresses: [OWN/24]\n"},
		"line 3 of " + interfaces:        {interfaces: static + "  up iptables -t nat -A POSTROUTING -j SNAT --to OWN\n"},
		"/etc/rc.local names":            {interfaces: static, "/etc/rc.local": "ip address add OWN/24 dev eth0\n"},
		"names 10.0.0.99 already":        {interfaces: static + "iface eth0:1 inet static\n  address 10.0.0.99/24\n"},
		"a boot or an upgrade writes":    {"/run/systemd/network/lan.network": "Address=OWN/24\n"},
		"says that a program writes":     {interfaces: "# Ansible managed\n" + static},
		"cloud-init writes /etc/network": {interfaces: "source 50-*\n", "/etc/network/50-cloud-init": static, "/etc/cloud/cloud.cfg": ""},
	} {
		_, err := hostWith(t, "10.0.0.5", managed, files).Check(t.Context(), eth0, netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("10.0.0.99"))
		if errs.KindOf(err) != errs.Refused || !strings.Contains(err.Error(), want) || errs.NextOf(err) == "" {
			t.Errorf("want a refusal with %q and advice, got %v", want, err)
		}
	}
}

func TestAnAdministratorsKeepConfigurationStays(t *testing.T) {
	for text, isAdded := range map[string]bool{"[Network]\n": true, "[Network]\nKeepConfiguration=yes\n": false} {
		h := hostWith(t, "", managed, map[string]string{"/etc/systemd/network/lan.network": text})
		if err := h.keepForeign(eth0.Index, netip.IPv6Loopback()); err != nil || h.exists("/run/systemd/network/lan.network.d/drover.conf") != isAdded {
			t.Errorf("with %q, want a drop-in: %t; error: %v", text, isAdded, err)
		}
	}
}
