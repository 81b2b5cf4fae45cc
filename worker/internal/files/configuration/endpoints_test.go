package configuration

import (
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
		h := hostWith(t, "1", "echo '"+text+"' > site; mkdir sites-available; echo localhost:1 | tee site.bak > sites-available/off")
		if got := strings.Join(h.Endpoints(Program{Names: []string{"web.service"}}, nil), " "); got != want {
			t.Errorf("%s names %q, not %q", text, got, want)
		}
	}
	if got := hostWith(t, "1", "").Endpoints(Program{}, []string{"app\x00--cache\x00127.0.0.1:6379\x00"}); len(got) != 1 {
		t.Errorf("a command line names %q", got)
	}
}
