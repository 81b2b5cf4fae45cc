package prepare

import (
	"context"
	"os"
	"slices"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
)

const (
	localeList    = "/etc/locale.gen"
	localeArchive = "/usr/lib/locale/locale-archive"
	localeGen     = "/usr/sbin/locale-gen"
)

// listedLocales returns the locales that this host generates, such as "en_US.UTF-8 UTF-8".
func listedLocales() (all []string) {
	text, _ := os.ReadFile(localeList) // a host without the file generates none
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) == 2 && words[0][0] != '#' {
			all = append(all, strings.Join(words, " "))
		}
	}
	return all
}

// addLocales adds all of the host's locales. Each database of PostgreSQL may have another.
func (f *finder) addLocales() {
	if f.Locales = listedLocales(); len(f.Locales) > 0 {
		f.add(localeGen, anywhere)
	}
}

// hasLocale reports whether a program can use the locale of a line of localeList.
func hasLocale(ctx context.Context, line string) bool {
	name, charset, _ := strings.Cut(line, " ")
	said, err := run(ctx, "env", "LC_ALL="+name, "locale", "charmap")
	return err == nil && said == charset
}

// generateLocale also lists the locale, so that an upgrade of its package keeps it.
func generateLocale(ctx context.Context, line string) error {
	if !slices.Contains(listedLocales(), line) {
		text, err := os.ReadFile(localeList)
		if err == nil {
			err = durable.ReplaceShared(localeList, []byte(strings.TrimRight(string(text), "\n")+"\n"+line+"\n"), 0o644)
		}
		if err != nil {
			return errs.New(errs.Failed, "add the locale %s: %w", line, err).WithNext("generate it there by hand, and repeat the command")
		}
	}
	_, err := run(ctx, localeGen, "--keep-existing")
	return err
}
