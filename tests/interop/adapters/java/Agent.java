package adapter;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import headroom.Decision;
import headroom.DeniedException;
import headroom.Event;
import headroom.HeadroomClient;
import headroom.HeadroomException;
import headroom.Lease;
import headroom.Request;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.Stream;

/** The agent of clients/conformance/README.md. */
public final class Agent {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final HeadroomClient client;
    private Lease lease;
    private ArrayNode events = JSON.createArrayNode();

    private Agent(JsonNode options) {
        client = Options.client(options).onEvent(this::record).build();
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Agent agent = new Agent(JSON.readTree(arguments[1]));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            System.out.println(agent.answer(JSON.readTree(line)));
        }
        agent.client.close();
    }

    private JsonNode answer(JsonNode call) throws IOException, InterruptedException {
        ObjectNode output = JSON.createObjectNode();
        try {
            run(call, requestOf(call), output);
        } catch (DeniedException e) {
            output.put("allowed", false);
        } catch (HeadroomException e) {
            if (e.isUnavailable()) {
                output.put("done", false);
            } else {
                output.put("error", e.code().name()).put("message", e.getMessage());
            }
        }
        return output;
    }

    private void run(JsonNode call, Request request, ObjectNode output) throws IOException, InterruptedException {
        switch (call.get("call").asText()) {
            case "check" -> describe(client.check(request), output);
            case "charge" -> output.put("done", client.charge(request));
            case "refund" -> output.put("done", client.refund(request));
            case "report" -> client.report(request, call.get("status").asInt());
            case "lease" -> {
                lease = client.acquire(request);
                output.put("allowed", true);
            }
            case "lost" -> output.put("lost", lease.isLost());
            case "release" -> lease.close();
            case "flood" -> flood(request, call.get("calls").asInt(), call.get("work_ms").asLong(), output);
            case "events" -> output.set("events", takeEvents());
            default -> throw new IllegalArgumentException("no such call: " + call);
        }
    }

    private static Request requestOf(JsonNode call) {
        Map<String, String> attributes = new HashMap<>();
        call.path("attributes").forEachEntry((name, value) -> attributes.put(name, value.asText()));
        Request request = Request.of(attributes).cost(call.path("cost").asLong(1));
        if (call.has("id")) {
            return request.id(call.get("id").asText()).age(Duration.ofMillis(call.get("age_ms").asLong()));
        }
        return request;
    }

    private static void describe(Decision decision, ObjectNode output) {
        output.put("allowed", decision.allowed()).put("failed", decision.failure().isPresent())
                .put("degraded", decision.degraded()).put("remembered", decision.remembered())
                .put("refundable", decision.refundable()).put("decided_by", decision.decidedBy().orElse(""));
        ObjectNode remaining = output.putObject("remaining");
        decision.limits().forEach(limit -> remaining.put(limit.name(), limit.remaining()));
    }

    private void flood(Request request, int calls, long workMs, ObjectNode output)
            throws IOException, InterruptedException {
        useOneCpu();
        ExecutorService handlers = Executors.newFixedThreadPool(200);
        List<CompletableFuture<Decision>> checks = Stream.generate(() -> client.checkAsync(request)).limit(calls)
                .map(check -> check.thenApplyAsync(decision -> work(decision, workMs), handlers)).toList();
        List<Decision> decisions = checks.stream().map(CompletableFuture::join).toList();
        handlers.shutdown();
        output.put("allowed", decisions.stream().filter(Decision::allowed).count());
        output.put("failed", decisions.stream().filter(decision -> decision.failure().isPresent()).count());
    }

    private static Decision work(Decision decision, long millis) {
        long end = System.nanoTime() + millis * 1_000_000;
        while (decision.allowed() && System.nanoTime() - end < 0) {
            Thread.onSpinWait();
        }
        return decision;
    }

    private static void useOneCpu() throws IOException, InterruptedException {
        String cpu = Files.readString(Path.of("/proc/self/status"))
                .replaceAll("(?s).*Cpus_allowed_list:\\s*(\\d+).*", "$1");
        Process taskset = new ProcessBuilder("taskset", "-a", "-p", "-c", cpu, "" + ProcessHandle.current().pid())
                .redirectOutput(ProcessBuilder.Redirect.DISCARD).redirectError(ProcessBuilder.Redirect.INHERIT).start();
        if (taskset.waitFor() != 0) {
            throw new IOException("taskset has failed");
        }
    }

    private synchronized void record(Event event) {
        events.addObject().put("method", event.method())
                .put("allowed", event.decision().map(Decision::allowed).orElse(null))
                .put("error", event.error().map(error -> error.code().name()).orElse(null));
    }

    private synchronized ArrayNode takeEvents() {
        ArrayNode taken = events;
        events = JSON.createArrayNode();
        return taken;
    }
}
