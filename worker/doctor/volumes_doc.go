package doctor

// The code in volumes*.go checks the directories whose files move with a workload: who else uses them, what a target has in
// their place, and whether they fit there. It also discovers such directories that the user has not named
// (discovery.go). Start with source.go and target.go.
