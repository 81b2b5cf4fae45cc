package doctor

import (
	"strings"
	"testing"

	"drover/engine"
)

func TestTheRefusalOfALargeDeletedFileNamesTheLimit(t *testing.T) {
	var f findings
	judgeLostFiles(&f, &engine.Options{}, seen{deleted: []file{{path: "/tmp/big", size: 1<<30 + 1}}})
	if len(f.list) != 1 || !strings.Contains(f.list[0].Detail, "1025 MiB") || !strings.Contains(f.list[0].Detail, "1 GiB") {
		t.Errorf("%+v", f.list)
	}
}
