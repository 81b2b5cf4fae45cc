package repository

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7"
	"go.yaml.in/yaml/v4"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/text"
)

// access is a bucket's entry in the credentials file.
type access struct {
	Endpoint  string `yaml:"endpoint"`
	Region    string `yaml:"region"`
	AccessKey string `yaml:"access_key"`
	SecretKey string `yaml:"secret_key"`
	CAFile    string `yaml:"ca_file"`
	// Addressing is a key of addressingStyles.
	Addressing string `yaml:"addressing"`

	url *url.URL
}

// addressingStyles say where a request names its bucket: in the path, or in the host name. The words are those of Amazon's
// own command.
var addressingStyles = map[string]minio.BucketLookupType{
	"": minio.BucketLookupAuto, "auto": minio.BucketLookupAuto, "path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS,
}

const (
	maxAccess = 1 << 20
	entryHas  = "endpoint, access_key and secret_key, and if needed region, addressing and ca_file"
)

// readAccess reads a bucket's entry. The file is read for every use, so new keys need no restart.
func readAccess(file, bucket string) (access, error) {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) || file == "" {
		return access{}, errs.New(errs.Refused, "there are no credentials for bucket %s: %s does not exist", bucket, file).
			WithNext("create it with mode 0600 on every worker, and give it an entry %s with %s", bucket, entryHas)
	}
	if err != nil {
		return access{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return access{}, err
	}
	if osfile.CheckOwned(file, info) != nil || info.Mode().Perm()&0o077 != 0 || !info.Mode().IsRegular() {
		return access{}, errs.New(errs.Refused, "%s holds keys, and is not a file that only root can read", file).WithNext("chown root %s; chmod 600 %[1]s", file)
	}
	content, err := io.ReadAll(io.LimitReader(f, maxAccess+1))
	if err != nil {
		return access{}, err
	}
	return parseAccess(content, file, bucket)
}

// parseAccess finds a bucket's entry. Its errors quote nothing from the file, because every viewer sees them.
func parseAccess(content []byte, file, bucket string) (a access, err error) {
	text, ok := text.Decode(content)
	if !ok || len(content) > maxAccess {
		return a, errs.New(errs.Invalid, "%s is not a short text file", file)
	}
	var all map[string]access
	in := yaml.NewDecoder(strings.NewReader(text))
	in.KnownFields(true)
	if err := errs.Except(in.Decode(&all), io.EOF); err != nil {
		where := file
		if line := regexp.MustCompile(`line \d+`).FindString(err.Error()); line != "" {
			where = line + " of " + file
		}
		return a, errs.New(errs.Invalid, "%s cannot be understood%s", where, likelyCause(text)).WithNext("write each bucket's name and a colon, and indented below it %s", entryHas)
	}
	a, ok = all[bucket]
	for _, pasted := range []*string{&a.Endpoint, &a.Region, &a.AccessKey, &a.SecretKey} {
		*pasted = strings.TrimSpace(*pasted)
	}
	if !ok || a.Endpoint == "" || a.AccessKey == "" || a.SecretKey == "" {
		return a, errs.New(errs.Refused, "%s has no complete entry for bucket %s", file, bucket).WithNext("give it one with %s", entryHas)
	}
	if !strings.Contains(a.Endpoint, "://") {
		a.Endpoint = "https://" + a.Endpoint
	}
	a.url, err = url.Parse(a.Endpoint)
	if err != nil || a.url.Scheme != "http" && a.url.Scheme != "https" || a.url.Hostname() == "" || a.url.User != nil || strings.Trim(a.url.Path, "/") != "" || a.url.RawQuery != "" {
		return a, errs.New(errs.Invalid, "the endpoint of bucket %s in %s is not of the form https://HOST[:PORT]", bucket, file)
	}
	a.Addressing = strings.ToLower(strings.TrimSpace(a.Addressing))
	return a, a.checkAddressing(file, bucket)
}

// checkAddressing refuses an addressing style that is unknown, or that cannot work with the endpoint.
func (a access) checkAddressing(file, bucket string) error {
	switch style, known := addressingStyles[a.Addressing]; {
	case !known:
		return errs.New(errs.Invalid, "the addressing of bucket %s in %s is not path, virtual or auto", bucket, file)
	case style == minio.BucketLookupDNS && net.ParseIP(a.url.Hostname()) != nil:
		return errs.New(errs.Invalid, "bucket %s in %s has virtual addressing, and an IP address as its endpoint", bucket, file).
			WithNext("use the server's name, or set `addressing: path`")
	}
	return nil
}

// likelyCause names what a text has that YAML does not allow and that is easy to overlook, after a colon.
func likelyCause(text string) string {
	switch {
	case strings.Contains(text, "\u00a0"):
		return ": the file has a no-break space, as from a web page"
	case strings.Contains(text, "\t"):
		return ": the file has a tab, and YAML is indented with spaces"
	case strings.Contains(text, "```"):
		return ": the file has a line of backquotes, as from Markdown"
	}
	return ""
}
