package headroom.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Declares what is special about a handler of Spring MVC, or about all handlers of a class. If both have one, the
 * limits of both apply, with the handler's cost. Handlers without one are checked too.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.TYPE})
public @interface RateLimit {
    /** Stands for the cost of the class, or else the property headroom.cost. */
    long INHERITED = Long.MIN_VALUE;

    /** The units that a request takes. */
    long cost() default INHERITED;

    /** The only limits that apply, beside those of the property headroom.limits. If neither names any, all apply. */
    String[] limits() default {};

    /** Leaves requests unchecked, except as the property headroom.address-limits says. */
    boolean exempt() default false;
}
