package linearizability

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	nodeCount = 3
	patience  = time.Minute
	// Of a node's four. It is below the ephemeral range, so that no connection takes the port of a node that is down.
	firstPort = 17400
)

type node struct {
	name      string
	http, api string
	process   *exec.Cmd
}

// cluster is one region of headroomd processes on loopback, with the files that `headroom init` writes.
// Only the test's own goroutine may start or signal them.
type cluster struct {
	t      *testing.T
	folder string
	nodes  [nodeCount]node
	client *http.Client
	token  string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await fails the test if try has not succeeded in time.
func await(t *testing.T, try func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (c *cluster) read(name string) []byte {
	data, err := os.ReadFile(filepath.Join(c.folder, name))
	must(c.t, err)
	return data
}

// writeFiles runs the headroom that is beside headroomd.
func (c *cluster) writeFiles() {
	network := fmt.Sprintf("127.%d.%d", 1+rand.N(254), rand.N(255))
	var hosts []string
	for i := range c.nodes {
		address := func(offset int) string { return fmt.Sprintf("%s.%d:%d", network, i+1, firstPort+offset) }
		c.nodes[i] = node{name: fmt.Sprintf("eu-%d", i+1), http: address(2), api: address(3)}
		hosts = append(hosts, address(0))
	}
	command := exec.Command(filepath.Join(filepath.Dir(*headroomd), "headroom"), "init", "prod",
		"eu="+strings.Join(hosts, ","), "--data", "data")
	command.Dir, command.Stderr = c.folder, os.Stderr
	must(c.t, command.Run())
}

func (c *cluster) write(name, text string) {
	must(c.t, os.WriteFile(filepath.Join(c.folder, name), []byte(text), 0o600))
}

func startCluster(t *testing.T, limits string) *cluster {
	folder, err := os.MkdirTemp("", "headroom-linearizability-")
	must(t, err)
	c := &cluster{t: t, folder: folder}
	t.Cleanup(c.stop)
	c.writeFiles()
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(c.read("prod/clients/eu/admin/ca.pem"))
	c.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients, TLSClientConfig: trust}}
	c.token = strings.TrimSpace(string(c.read("prod/clients/eu/admin/token")))
	for i, n := range c.nodes {
		c.write(filepath.Join("prod/nodes", n.name, "limits.yaml"), limits)
		c.start(i)
	}
	c.awaitReady()
	return c
}

func (c *cluster) start(i int) {
	n := &c.nodes[i]
	log, err := os.OpenFile(filepath.Join(c.folder, n.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(c.t, err)
	defer log.Close()
	process := exec.Command(*headroomd, "--config", filepath.Join(c.folder, "prod/nodes", n.name, "node.yaml"))
	process.Stdout, process.Stderr = log, log
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(c.t, process.Start())
	n.process = process
}

func (c *cluster) signal(i int, signal syscall.Signal) {
	must(c.t, c.nodes[i].process.Process.Signal(signal))
}

func (c *cluster) kill(i int) {
	n := &c.nodes[i]
	c.signal(i, syscall.SIGKILL)
	err := n.process.Wait()
	if n.process.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		c.t.Errorf("%s had ended by itself: %v", n.name, err)
	}
	n.process = nil
}

func (c *cluster) stop() {
	for i := range c.nodes {
		if c.nodes[i].process != nil {
			c.kill(i)
		}
	}
	if c.t.Failed() {
		c.t.Logf("files and logs are in %s", c.folder)
	} else {
		must(c.t, os.RemoveAll(c.folder))
	}
}

func (c *cluster) awaitReady() {
	for i := range c.nodes {
		await(c.t, func() error {
			_, err := c.fetch(http.MethodGet, c.nodes[i].http+"/readyz", nil, time.Second)
			return err
		})
	}
}

func (c *cluster) fetch(method, url string, body []byte, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "https://"+url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	response, err := c.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, answer)
	}
	return answer, err
}

// call sends one method of the JSON API to a node.
func (c *cluster) call(i int, method string, params map[string]any, timeout time.Duration, result any) error {
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	answer, err := c.fetch(http.MethodPost, c.nodes[i].api+"/v1/"+method, body, timeout)
	if err != nil {
		return err
	}
	return json.Unmarshal(answer, result)
}
