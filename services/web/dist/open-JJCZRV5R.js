import{a}from"./chunk-42IM4QLI.js";import"./chunk-UCMHGEGF.js";import"./chunk-IQCBVEJO.js";import"./chunk-G3OMC7TI.js";import"./chunk-SQE76S5B.js";export{a as open};
