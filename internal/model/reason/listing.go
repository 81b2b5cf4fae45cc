package reason

// listings has the command that lists each kind of thing.
var listings = map[string]string{
	"service":     "drover list",
	"workload":    "drover list",
	"host":        "drover list hosts",
	"migration":   "drover list moves",
	"plan":        "drover list plans",
	"group":       "drover list groups",
	"maintenance": "drover list maintenances",
	"operator":    "drover list operators",
	"coordinator": "drover status",
}

// Listing returns the command that lists all things of a kind, such as "host".
func Listing(kind string) string {
	if command, ok := listings[kind]; ok {
		return command
	}
	return "drover top"
}
