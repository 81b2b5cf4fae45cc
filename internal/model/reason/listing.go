package reason

// listings has the command that lists each kind of thing.
var listings = map[string]string{
	"service":     "drover workloads",
	"workload":    "drover workloads",
	"host":        "drover hosts",
	"migration":   "drover migrations",
	"plan":        "drover plans",
	"group":       "drover groups",
	"maintenance": "drover maintenance list",
	"operator":    "drover operator list",
	"coordinator": "drover status",
}

// Listing returns the command that lists all things of a kind, such as "host".
func Listing(kind string) string {
	if command, ok := listings[kind]; ok {
		return command
	}
	return "drover top"
}
