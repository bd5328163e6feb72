/**
 * What the servlet filter, Spring and the gateway share: it reads a request's attributes and answers as forward auth
 * does. Applications use {@link headroom.http.Settings}, {@link headroom.http.Source}, {@link headroom.http.Reply} and
 * {@link headroom.http.RateLimitHeaders}. The other classes are public only for those integrations, and may change.
 */
package headroom.http;
