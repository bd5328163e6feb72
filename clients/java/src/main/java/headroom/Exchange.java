package headroom;

import java.util.function.Consumer;

/** One request on one connection, and its outcome. Times are those of the {@link EventLoop}'s clock. */
final class Exchange {
    enum Outcome {
        ANSWERED,
        /** The connection could not be made, or has ended. */
        BROKEN,
        /** The node has sent nothing for too long. */
        SILENT,
        /** The node is answering, but the call's time is over. */
        LATE,
        /** The request was not sent, because its id may have expired. */
        EXPIRED
    }

    final long msgid;
    final byte[] request;
    final long startedMs;
    /** The longest silence of the node. */
    final long patienceMs;
    final long deadlineMs;
    final Consumer<Exchange> onOutcome;

    /** The real time after which the request must not be sent. */
    long sendBy = Long.MAX_VALUE;
    /** Whether the node may have got the request. */
    boolean sent;
    /** In real time. */
    long sentAt;
    Outcome outcome;
    long finishedMs;
    Wire.Response response;
    /** Why there is no response. */
    String problem;

    Exchange(long msgid, byte[] request, long startedMs, long patienceMs, long timeLeftMs,
            Consumer<Exchange> onOutcome) {
        this.msgid = msgid;
        this.request = request;
        this.startedMs = startedMs;
        this.patienceMs = patienceMs;
        this.deadlineMs = startedMs + timeLeftMs;
        this.onOutcome = onOutcome;
    }
}
