package main

import (
	"bytes"
	"context"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
)

// turnFile holds the number of a turn of the rotation. Each commit after the file's last change is one turn later.
const turnFile = ".ci/turn"

func git(ctx context.Context, args ...string) (string, error) {
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return "", errs.New(errs.Failed, "git %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(said.Bytes())).
			WithNext("run it in a clone of drover's repository")
	}
	return strings.TrimSpace(string(out)), nil
}

// testedCommit names the source that is tested: the last commit that has changed more than the record, and a "+" if
// files have changed since.
func testedCommit(ctx context.Context) (string, error) {
	const source = ":(exclude)" + recordFile
	commit, err := git(ctx, "log", "-1", "--abbrev=8", "--format=%h", "--", ".", source)
	if err != nil {
		return "", err
	}
	changed, err := git(ctx, "status", "--porcelain", "--", ".", source)
	if changed != "" {
		commit += "+"
	}
	return commit, err
}

// commitsFrom returns a commit of HEAD's history and those after it, named as by testedCommit.
func commitsFrom(ctx context.Context, first string) ([]string, error) {
	if _, err := git(ctx, "merge-base", "--is-ancestor", "--end-of-options", first, "HEAD"); err != nil {
		return nil, errs.New(errs.Invalid, "%q is no commit in the history of HEAD", first).WithNext("git log --oneline")
	}
	all, err := git(ctx, "log", "--abbrev=8", "--format=%h", "HEAD", "--not", first+"^@")
	return strings.Fields(all), err
}

// turnAtHead returns what HEAD says of the rotation. It ignores the working tree, so that each run of a commit chooses
// the same tests.
func turnAtHead(ctx context.Context) (t turn, err error) {
	ask := func(args ...string) (out string) {
		if err == nil {
			out, err = git(ctx, args...)
		}
		return out
	}
	number, text := ask("show", "HEAD:"+turnFile), ask("show", "HEAD:"+recordFile)
	later := ask("rev-list", "--count", "--no-merges", ask("log", "-1", "--format=%H", "--", turnFile)+"..HEAD")
	log := ask("log", "--no-merges", "--max-count=200", "--format=%x00", "--name-only", "--no-renames")
	if err != nil {
		return t, err
	}
	first, err := strconv.Atoi(number)
	if err != nil || first < 1 {
		return t, errs.New(errs.Invalid, "%s has %q", turnFile, number).WithNext("commit it with a number from 1 on")
	}
	commits, _ := strconv.Atoi(later) // git has counted them
	t = turn{number: first + commits, changes: changesSinceLastTurn(log)}
	t.record, err = parseRecord([]byte(text))
	return t, err
}

// changesSinceLastTurn returns the files of each commit in a log, newest first. It stops at an earlier commit that has
// changed turnFile, because that one has had a run.
func changesSinceLastTurn(log string) (changes [][]string) {
	for commit := range strings.SplitSeq(strings.TrimPrefix(log, "\x00"), "\x00") {
		files := strings.Fields(commit)
		if len(changes) > 0 && slices.Contains(files, turnFile) {
			break
		}
		changes = append(changes, files)
	}
	return changes
}
