import{a}from"./chunk-ZZDHQ5QW.js";import"./chunk-UCMHGEGF.js";import"./chunk-Q3SX36IF.js";import"./chunk-Z4YNCMOS.js";import"./chunk-SQE76S5B.js";export{a as open};
