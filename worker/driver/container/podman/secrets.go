package podman

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
)

// podman copies a mounted secret into the container's bundle when it makes the container, and looks up a secret that is
// passed in an environment variable at each start. So the target needs a secret of that name. It gets the source's if
// it has none, and keeps its own otherwise; the container's copy comes along either way.

// secretUse is what podman's descriptions of a container say of its secrets.
type secretUse struct {
	Secrets       []struct{ Name string } // those that are mounted
	CreateCommand []string
}

// names returns the names of the container's secrets. It may list too many, if the program in the container has a
// --secret option too.
func (u secretUse) names() (all []string) {
	for _, s := range u.Secrets {
		all = append(all, s.Name)
	}
	for i, word := range u.CreateCommand {
		value, ok := strings.CutPrefix(word, "--secret=")
		if word == "--secret" && i+1 < len(u.CreateCommand) {
			value, ok = u.CreateCommand[i+1], true
		}
		for option := range strings.SplitSeq(value, ",") {
			if name := strings.TrimPrefix(option, "source="); ok && !strings.Contains(name, "=") {
				all = append(all, name)
			}
		}
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(name string) bool { return !manager.IsSecretName(name) })
}

// storedSecret returns the content of one of this host's secrets, or nil if it has none of that name.
func (p podmanManager) storedSecret(ctx context.Context, name string) ([]byte, error) {
	var found []struct {
		Spec       struct{ Name string }
		SecretData string
	}
	err := p.ask(ctx, &found, "secret", "inspect", "--showsecret", "--", name)
	if manager.IsMissing(err) || err == nil && (len(found) == 0 || found[0].Spec.Name != name) { // podman also takes it for the beginning of an id
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return []byte(found[0].SecretData), nil
}

// secretsOf reads a container's secrets.
func (p podmanManager) secretsOf(ctx context.Context, c manager.Container, u secretUse) (all map[string]manager.Secret, err error) {
	all = map[string]manager.Secret{}
	for _, name := range u.names() {
		var s manager.Secret
		if s.Mounted, err = os.ReadFile(c.SecretFile(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if s.Stored, err = p.storedSecret(ctx, name); err != nil {
			return nil, err
		}
		if s.Mounted != nil && (s.Stored == nil || bytes.ContainsRune(s.Stored, utf8.RuneError)) { // it is gone, or is not text
			s.Stored = s.Mounted
		}
		if s.Stored != nil {
			all[name] = s
		}
	}
	return all, nil
}

// secretSum returns a digest by which two hosts compare a secret. Invalid UTF-8 is replaced first, as it is in podman's
// output.
func secretSum(id string, content []byte) string {
	sum := sha256.Sum256([]byte(id + string([]rune(string(content)))))
	return hex.EncodeToString(sum[:16])
}

// secrets adds the digests of the container's secrets to the report.
func (e *examination) secrets(ctx context.Context) error {
	all, err := e.secretsOf(ctx, e.Container, e.is.Config.secretUse)
	if len(all) > 0 {
		e.Report.Needs.Secrets = map[string]string{}
	}
	for name, s := range all {
		e.Report.Needs.Secrets[name] = secretSum(e.Container.ID, s.Stored)
	}
	return err
}

// compareSecrets returns the secrets of an incoming container that this host lacks, and those that have other content
// here.
func (p podmanManager) compareSecrets(ctx context.Context, c *workerapi.Container) (lacking, other []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.Secrets)) {
		if !manager.IsSecretName(name) {
			return nil, nil, errs.New(errs.Invalid, "%q cannot name a secret", name)
		}
		switch has, err := p.storedSecret(ctx, name); {
		case err != nil:
			return nil, nil, err
		case has == nil:
			lacking = append(lacking, name)
		case secretSum(c.ID, has) != c.Secrets[name]:
			other = append(other, name)
		}
	}
	return lacking, other, nil
}

func (p podmanManager) checkSecrets(ctx context.Context, inv workerapi.Inventory, _ podmanInfo) (found manager.Findings, err error) {
	lacking, other, err := p.compareSecrets(ctx, inv.Container)
	for _, name := range lacking {
		found.Note("", "secret %s comes along, and leaves with the container", name)
	}
	for _, name := range other {
		found.Undecided("secret:"+name, "compare `podman secret inspect --showsecret "+name+"` on both hosts",
			"secret %s has other content here: the container keeps its own, and may get this one when it is restarted", name)
	}
	return found, err
}

// makeSecrets gives this host those of a container's secrets that it lacks.
func (p podmanManager) makeSecrets(ctx context.Context, r manager.Records) error {
	ctx, cancel := context.WithTimeout(ctx, podmanTime)
	defer cancel()
	for name, s := range r.Secrets {
		has, err := p.storedSecret(ctx, name)
		if err == nil && has == nil {
			cmd := p.command(ctx, "", "secret", "create", "--", name, "-")
			cmd.Stdin = bytes.NewReader(s.Stored)
			if err = finish(cmd); err != nil {
				if has, _ := p.storedSecret(ctx, name); has != nil { // it has just come with another container
					err = nil
				}
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keepSecrets gives a newly created container the mounted secrets that it had on the source. The files keep their
// owners and modes.
func keepSecrets(c manager.Container, cfg manager.Config, r manager.Records) (err error) {
	for _, m := range cfg.Mounts {
		if m.IsBind() && strings.Contains(m.Source, c.ID) {
			err = errors.Join(err, manager.MakeMountPoints(m.Source, c.SecretsIn(cfg, m.Destination)))
		}
	}
	for name, s := range r.Secrets {
		if s.Mounted != nil {
			err = errors.Join(err, os.WriteFile(c.SecretFile(name), s.Mounted, 0o600))
		}
	}
	return err
}

// removeSecrets removes the secrets that came with a container which is gone, unless another one has them.
func (p podmanManager) removeSecrets(ctx context.Context, c manager.Container) error {
	if len(c.Brought) == 0 {
		return nil
	}
	others, err := p.list(ctx, nil)
	var all []podmanContainer
	if err == nil && len(others) > 0 {
		err = p.ask(ctx, &all, append([]string{"container", "inspect"}, others...)...)
	}
	if manager.IsMissing(err) {
		return p.removeSecrets(ctx, c) // one was removed just now
	}
	for _, name := range c.Brought {
		used := slices.ContainsFunc(all, func(other podmanContainer) bool { return slices.Contains(other.Config.names(), name) })
		if err != nil || used {
			continue
		}
		var has []byte
		if has, err = p.storedSecret(ctx, name); has != nil {
			err = p.ask(ctx, nil, "secret", "rm", "--", name)
		}
	}
	return err
}

// exportSecrets adds a container's secrets to its records.
func (p podmanManager) exportSecrets(ctx context.Context, c manager.Container, r *manager.Records) (err error) {
	var u secretUse
	unread := json.Unmarshal(r.Files[configFile], &u)
	r.Secrets, err = p.secretsOf(ctx, c, u)
	return cmp.Or(unread, err)
}
