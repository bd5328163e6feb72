package linearizability

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

const (
	nodeCount = 3
	patience  = time.Minute
)

type node struct {
	name                   string
	rpc, gossip, http, api string
	process                *exec.Cmd
}

// cluster is one region of headroomd processes on loopback. Only the test's own goroutine may start or signal them.
type cluster struct {
	t      *testing.T
	folder string
	nodes  [nodeCount]node
	client *http.Client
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

// findPorts stays below the ephemeral range, so that no connection takes the port of a node that is down.
func (c *cluster) findPorts() {
	port := 20000 + os.Getpid()%500*20
	for i := range c.nodes {
		n := &c.nodes[i]
		for _, address := range []*string{&n.rpc, &n.gossip, &n.http, &n.api} {
			await(c.t, func() error {
				port++
				*address = fmt.Sprintf("127.0.0.1:%d", port)
				listener, err := net.Listen("tcp", *address)
				if err != nil {
					return err
				}
				return listener.Close()
			})
		}
	}
}

func (c *cluster) write(name, text string) {
	must(c.t, os.WriteFile(filepath.Join(c.folder, name), []byte(text), 0o600))
}

func startCluster(t *testing.T, limits string) *cluster {
	folder, err := os.MkdirTemp("", "headroom-linearizability-")
	must(t, err)
	c := &cluster{t: t, folder: folder, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}}
	t.Cleanup(c.stop)
	secret := make([]byte, 32)
	_, err = rand.Read(secret)
	must(t, err)
	c.write("secret", fmt.Sprintf("%x\n", secret))
	c.write("limits.yaml", limits)
	c.findPorts()
	for i := range c.nodes {
		n := &c.nodes[i]
		n.name = fmt.Sprintf("eu-%d", i+1)
		c.write(n.name+".yaml", fmt.Sprintf(`node: {name: %s, region: eu, data: %[1]s}
listen: {rpc: "%s", gossip: "tcp://%s", http: "%s", api: "%s"}
cluster: {name: test, secret_file: secret, join: ["tcp://%s", "tcp://%s", "tcp://%s"]}
limits: limits.yaml
`, n.name, n.rpc, n.gossip, n.http, n.api, c.nodes[0].gossip, c.nodes[1].gossip, c.nodes[2].gossip))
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
	process := exec.Command(*headroomd, "--config", filepath.Join(c.folder, n.name+".yaml"))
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
	request, err := http.NewRequestWithContext(ctx, method, "http://"+url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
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
