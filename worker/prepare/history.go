package prepare

import (
	"encoding/json"
	"os"
	"path/filepath"

	"drover/internal/durable"
	"drover/internal/errs"
)

// history is what a host remembers of its preparations.
type history struct {
	// Workloads and Hosts are those of workerapi.Prepared.
	Workloads []string          `json:"workloads,omitempty"`
	Hosts     map[string]string `json:"hosts"`
	// Installed are the packages that drover has brought, and Held those that it has put on hold.
	Installed []string `json:"installed,omitempty"`
	Held      []string `json:"held,omitempty"`
	// Unavailable says why apt could not get a package the last time, by its name.
	Unavailable map[string]string `json:"unavailable"`
	// Renumbering has the changes that have begun and not ended.
	Renumbering []move `json:"renumbering,omitempty"`
}

const historyFile = "history.json"

// readHistory returns an empty history for a host that was never prepared.
func readHistory(dir string) *history {
	h := &history{Hosts: map[string]string{}, Unavailable: map[string]string{}}
	if text, err := os.ReadFile(filepath.Join(dir, historyFile)); err == nil {
		_ = json.Unmarshal(text, h) // it is replaced atomically, and the next preparation compares anew
	}
	return h
}

func (h *history) save(dir string) error {
	text, err := json.Marshal(h)
	if err == nil {
		err = durable.Replace(filepath.Join(dir, historyFile), text)
	}
	return errs.WrapAs(errs.Failed, err, "save the history of this host's preparations")
}
