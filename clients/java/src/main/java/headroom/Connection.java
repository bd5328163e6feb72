package headroom;

import headroom.Exchange.Outcome;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.function.Consumer;

/**
 * One connection to a node, which all calls share. Requests wait in a queue while it connects, and those of one round
 * of the {@link EventLoop} go out in one write. Only the loop's thread uses it.
 */
final class Connection {
    private static final int BATCH_BYTES = 64 << 10;
    private static final String SILENCE = "did not answer in time";

    private final EventLoop loop;
    private final Dialer dialer;
    private final Settings settings;
    private final long openedMs;

    private final Map<Long, Exchange> waiting = new HashMap<>();
    private final Queue<Exchange> unsent = new ArrayDeque<>();
    private long lastMsgid;
    private ByteBuffer input;
    private ByteBuffer output = ByteBuffer.allocate(0);

    private SelectionKey key;
    /** It is null until the connection is established. */
    private Transport transport;
    private boolean ended;
    private long heardMs;

    Connection(EventLoop loop, Endpoint endpoint, Settings settings) {
        this.loop = loop;
        this.settings = settings;
        openedMs = loop.waitedMs();
        loop.add(this);
        authenticate();
        dialer = new Dialer(loop, endpoint, settings, this);
        dialer.start();
    }

    /** Sends the token, if any. Nobody waits for the answer: a refusal shows in the calls that follow. */
    void authenticate() {
        if (settings.token() != null) {
            long timeoutMs = settings.otherTimeoutMs();
            send("auth", Map.of("token", settings.token()), timeoutMs, timeoutMs, _ -> { });
        }
    }

    /** The outcome comes in a task of its own. */
    Exchange send(String method, Map<String, ?> params, long patienceMs, long timeLeftMs,
            Consumer<Exchange> onOutcome) {
        lastMsgid = lastMsgid % 0xffff_fffeL + 1;
        byte[] request = Wire.encode(lastMsgid, method, params);
        Exchange exchange = new Exchange(lastMsgid, request, loop.waitedMs(), patienceMs, timeLeftMs, onOutcome);
        waiting.put(exchange.msgid, exchange);
        unsent.add(exchange);
        return exchange;
    }

    boolean isWaiting() {
        return transport == null || !waiting.isEmpty();
    }

    boolean hasEnded() {
        return ended;
    }

    /** Takes the socket over from the dialer, with what that has read beyond the handshake. */
    void establish(Transport ready, SelectionKey itsKey, ByteBuffer received) {
        transport = ready;
        input = received;
        key = itsKey;
        key.attach((Runnable) this::onSelected);
        heardMs = loop.waitedMs();
    }

    private void onSelected() {
        try {
            read();
        } catch (IOException e) {
            end(e.toString());
        }
    }

    private void read() throws IOException {
        if (input.remaining() < Transport.READ_BYTES) {
            input = ByteBuffer.allocate(2 * input.capacity()).put(input.flip());
        }
        int before = input.position();
        boolean open = transport.read(input);
        if (input.position() > before) {
            heardMs = loop.waitedMs();
            input.flip();
            for (Wire.Response response = Wire.decode(input); response != null; response = Wire.decode(input)) {
                Exchange exchange = waiting.get(response.msgid());
                if (exchange != null && exchange.sent) {
                    exchange.response = response;
                    finish(exchange, Outcome.ANSWERED, null);
                }
            }
            input.compact();
        }
        if (!open) {
            end("closed the connection");
        }
    }

    /** Writes what the socket takes. */
    void flush() {
        if (ended || transport == null) {
            return;
        }
        try {
            boolean written = transport.write(output);
            while (written && !output.hasRemaining() && !unsent.isEmpty()) {
                output = nextBatch();
                written = transport.write(output);
            }
            key.interestOps(written ? SelectionKey.OP_READ : SelectionKey.OP_READ | SelectionKey.OP_WRITE);
        } catch (IOException e) {
            end(e.toString());
        }
    }

    private ByteBuffer nextBatch() {
        ByteArrayOutputStream batch = new ByteArrayOutputStream(256);
        long now = Threads.nowMs();
        while (batch.size() < BATCH_BYTES && !unsent.isEmpty()) {
            Exchange exchange = unsent.remove();
            if (now > exchange.sendBy) {
                finish(exchange, Outcome.EXPIRED, "the call may have been carried out, and its id has expired");
            } else {
                exchange.sent = true;
                exchange.sentAt = now;
                batch.writeBytes(exchange.request);
            }
        }
        return ByteBuffer.wrap(batch.toByteArray());
    }

    /** Ends the exchanges that have waited enough. */
    void onTick() {
        long now = loop.waitedMs();
        for (Exchange exchange : List.copyOf(waiting.values())) {
            boolean silent = now - Math.max(exchange.startedMs, heardMs) >= exchange.patienceMs;
            if (silent && transport != null) {
                end(Outcome.SILENT, SILENCE);
                return;
            } else if (silent) { // It goes on connecting, for later calls.
                finish(exchange, Outcome.SILENT, SILENCE);
            } else if (now >= exchange.deadlineMs) {
                finish(exchange, Outcome.LATE, "had not answered at the call's deadline");
            }
        }
        unsent.removeIf(exchange -> exchange.outcome != null);
        if (transport == null && now - openedMs >= settings.checkTimeoutMs()) {
            end(Outcome.SILENT, SILENCE);
        } else {
            dialer.onTick();
        }
    }

    private void finish(Exchange exchange, Outcome outcome, String problem) {
        waiting.remove(exchange.msgid);
        exchange.outcome = outcome;
        exchange.finishedMs = loop.waitedMs();
        exchange.problem = problem;
        loop.execute(() -> exchange.onOutcome.accept(exchange));
    }

    void end(String problem) {
        end(Outcome.BROKEN, problem);
    }

    private void end(Outcome outcome, String problem) {
        ended = true;
        dialer.close();
        if (transport != null && transport.channel.isOpen()) {
            closeChannel();
        }
        unsent.clear();
        List.copyOf(waiting.values()).forEach(exchange -> finish(exchange, outcome, problem));
    }

    private void closeChannel() {
        try (SocketChannel closing = transport.channel) {
            if (!waiting.isEmpty()) {
                // After a reset, a stalled node drops the requests that it has not read.
                closing.setOption(StandardSocketOptions.SO_LINGER, 0);
            }
        } catch (IOException e) {
            settings.warnings().warn("cannot close a connection", e);
        }
    }
}
