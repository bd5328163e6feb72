/** For the tests of an application. With a client that fails open, they would pass without any limiter. */

export { type DevNode, startNode } from "./testing/dev-node.js";
export { type FakeCall, type FakeNode, startFake } from "./testing/fake-node.js";
