package startfiles

import (
	"os/exec"
	"strings"
	"testing"
)

func TestSettingsNameLocalEndpoints(t *testing.T) {
	for text, want := range map[string]string{
		"proxy_pass http://127.0.0.1:8000/;":                     "127.0.0.1:8000",
		"targets: [localhost:9100, [::1]:9101]":                  "[::1]:9101 localhost:9100",
		"DATABASE_URL=postgres://shop@localhost:5432/shop":       "localhost:5432",
		"fastcgi_pass unix:/run/php/fpm;":                        "/run/php/fpm",
		"SetHandler proxy:unix:/run/a.sock|fcgi://localhost":     "/run/a.sock",
		"url = unix:///run/redis/r; socket=/run/my/mysqld.sock":  "/run/my/mysqld.sock /run/redis/r",
		"  # fastcgi_pass 127.0.0.1:9000;":                       "",
		"; listen = 127.0.0.1:9000":                              "",
		"10.127.0.0.1:80 notlocalhost:80 10.0.0.1:80 /a.sockets": "",
	} {
		h := configurationHostWith(t, "echo '"+text+"' > site; mkdir sites-available; echo localhost:1 | tee site.bak > sites-available/off")
		if got := strings.Join(h.Endpoints(ConfigProgram{Names: []string{"web.service"}}, nil), " "); got != want {
			t.Errorf("%s names %q, not %q", text, got, want)
		}
	}
	if got := configurationHostWith(t, "").Endpoints(ConfigProgram{}, []string{"app\x00--cache\x00127.0.0.1:6379\x00"}); len(got) != 1 {
		t.Errorf("a command line names %q", got)
	}
}

// configurationHostWith runs a script in the directory /etc/web of a new host.
func configurationHostWith(t *testing.T, script string) ConfigHost {
	t.Helper()
	root := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "mkdir -p etc/web; cd etc/web; "+script)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return ConfigHost{Root: root, Moves: func(path string) bool { return path == "/etc/web/volume" }}
}
