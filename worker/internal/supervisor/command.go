package supervisor

import "strings"

// commandLineOf returns the words of a service's ExecStart=, "" unless it has exactly one.
func commandLineOf(service map[string]any) string {
	all, _ := service["ExecStart"].([][]any) // path, arguments, …: org.freedesktop.systemd1(5)
	if len(all) != 1 || len(all[0]) < 2 {
		return ""
	}
	words, _ := all[0][1].([]string)
	return strings.Join(words, " ")
}

// variablesOf returns the names that a service's Environment= sets.
func variablesOf(service map[string]any) (names []string) {
	all, _ := service["Environment"].([]string)
	for _, setting := range all {
		name, _, _ := strings.Cut(setting, "=")
		names = append(names, name)
	}
	return names
}
