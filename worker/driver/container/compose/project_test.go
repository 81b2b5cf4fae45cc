package compose

import (
	"fmt"
	"testing"
)

func TestCallsOfComposeAreFoundInScripts(t *testing.T) {
	shop := Service{Project: "shop", Dir: "/srv/shop", Files: []string{"/srv/shop/compose.yaml"}}
	scripts := map[string]string{
		"/srv/shop/up.sh": "#!/bin/sh\n# it's ours\ncd \"$(dirname \"$0\")\" || exit\nexec docker compose \\\n up",
		"/srv/shop/long":  `DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"; docker-compose -f "$DIR/compose.yaml" up --wait`,
		"/loop":           "/loop",
	}
	for text, want := range map[string]string{
		"cd /srv/shop && /usr/bin/docker compose exec -T db sh -c 'a; b' >/x": "exec ",
		"docker compose --profile a -p shop up -d":                            "up ",
		"sudo docker compose --project-directory=/srv/shop/ down":             "down ",
		`C="docker compose -f /srv/shop/compose.yaml"; $C pull; $C up`:        "pull up stays ",
		"flock /x sh -c 'cd /srv; cd shop; docker compose start'":             "start ",
		"/srv/shop/up.sh":     "up stays ",
		"bash /srv/shop/long": "up ",
		"cd /srv/shop; COMPOSE_PROJECT_NAME=test docker compose up":  "",
		"cd /srv/shop; docker compose -f other.yaml up":              "",
		"cd /srv/shop; echo docker compose up # ; docker compose up": "",
		"/loop; docker compose -p":                                   "",
	} {
		got := ""
		for _, c := range (Shell{Script: func(at string) string { return scripts[at] }}).Text(text) {
			if c.IsFor(shop) {
				got += c.Verb + map[bool]string{true: " stays"}[c.Stays()] + " "
			}
		}
		if got != want {
			t.Errorf("%s: found %q, want %q", text, got, want)
		}
	}
}

func TestAServiceDependsOnWhatItsDependenciesDo(t *testing.T) {
	var all Containers
	for _, s := range [][2]string{{"app", "migrate:" + Completed + ":false"}, {"db", ""}, {"migrate", "db:" + Healthy + ":false,app"}} {
		labels := map[string]string{label + "project": "shop", label + "oneoff": "False", label + "service": s[0], label + "depends_on": s[1]}
		all = append(all, Container{Service: Of(labels), ID: s[0], Name: s[0]})
	}
	var names []string
	for _, c := range all.Before(all[0].Service) {
		names = append(names, c.Name)
	}
	if fmt.Sprint(names) != "[migrate db]" || !all.Await(all[1].Service, Healthy) || all.Await(all[0].Service, Healthy) {
		t.Errorf("app comes after %v in %v", names, all)
	}
}
