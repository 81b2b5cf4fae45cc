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
