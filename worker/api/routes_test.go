package api

import (
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/calltest"
)

var validSpec = workload.Spec{Name: "web", Kind: workload.Run, Command: []string{"true"}}

var bothEnds = calltest.API[Worker]{
	Client:  NewClient,
	Handler: NewHandler,
	Args: map[string][]any{
		"Examine":     {validSpec},
		"ExamineAll":  {[]workload.Spec{validSpec}},
		"Exec":        {"web", ExecRequest{Command: []string{"true"}}},
		"Open":        {OpenRequest{Migration: "m-1"}},
		"PointFiles":  {"web", PointRef{Dir: "/points/1"}, FilesQuery{Path: "/etc"}},
		"Start":       {validSpec},
		"StoreBackup": {BackupPiece{Cluster: "test"}},
		"Update":      {validSpec},
	},
}

func TestEveryRowReachesItsMethodAsItWasReleased(t *testing.T) {
	bothEnds.Check(t, "testdata/requests.txt")
}
