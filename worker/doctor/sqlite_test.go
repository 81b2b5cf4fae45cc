package doctor

import (
	"fmt"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

func TestAnOpenDatabaseOfAnOldSQLiteIsRefused(t *testing.T) {
	tree, dir := victim(t, "database,log")
	f, ok := find(inspect(t, tree, adopted()).Findings, "sqlite", workerapi.NoGo)
	if want := fmt.Sprintf("process %d", tree.Pid); !ok || !strings.Contains(f.Detail, want) || f.Decision != "sqlite:"+dir+"/shop.db" {
		t.Errorf("%+v", f)
	}
	tree, _ = victim(t, "new-database,log")
	if f, ok := find(inspect(t, tree, adopted()).Findings, "sqlite", workerapi.Go); !ok || f.Grade == workerapi.Warning {
		t.Errorf("opened as SQLite does since 3.31: %+v", f)
	}
	tree, _ = victim(t, "log,reader")
	if f, refused := find(inspect(t, tree, adopted()).Findings, "sqlite", workerapi.NoGo); refused {
		t.Errorf("without a database: %+v", f)
	}
}
