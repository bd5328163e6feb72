import js from "@eslint/js";
import globals from "globals";

const MARKUP_SINKS = ["innerHTML", "outerHTML", "insertAdjacentHTML"];

export default [
    js.configs.recommended,
    {
        languageOptions: {ecmaVersion: 2022, sourceType: "module", globals: globals.browser},
        rules: {
            "curly": "error",
            "eqeqeq": "error",
            "max-len": ["error", 120],
            "no-eval": "error",
            "no-restricted-properties": ["error", ...MARKUP_SINKS.map((property) => ({property}))],
            "no-var": "error",
            "prefer-const": "error",
        },
    },
];
